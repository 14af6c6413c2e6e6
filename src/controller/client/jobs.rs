//! The calls about jobs, cordons and healing.

use yakt_cluster::env::Env;

use super::{Client, ClientError};
use crate::api::{
    AlterHealingRequest, AlterJobRequest, CordonBrokersRequest, HealingStatus, Job, JobList,
    StartJobRequest,
};

impl<E: Env> Client<E> {
    /// The jobs and the cordons.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn jobs(&self) -> Result<JobList, ClientError> {
        self.get("/get_jobs").await
    }

    /// One job, with all its moves in flight.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn job(&self, id: u64) -> Result<Option<Job>, ClientError> {
        Ok(self.get::<JobList>(&format!("/get_jobs?id={id}")).await?.jobs.pop())
    }

    /// Starts a job, or resumes the unfinished one with the same goal.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn start_job(&self, request: &StartJobRequest) -> Result<Job, ClientError> {
        self.change("/start_job", request).await
    }

    /// Pauses, resumes or cancels a job, or changes its pace.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn alter_job(&self, request: &AlterJobRequest) -> Result<Job, ClientError> {
        self.change("/alter_job", request).await
    }

    /// Keeps new replicas away from brokers, or allows them again.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn cordon_brokers(&self, request: &CordonBrokersRequest) -> Result<(), ClientError> {
        self.change("/cordon_brokers", request).await
    }

    /// The settings of healing, and what it would do now.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn healing(&self) -> Result<HealingStatus, ClientError> {
        self.get("/describe_healing").await
    }

    /// Turns healing on or off, changes its settings, or marks brokers as in maintenance.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn alter_healing(&self, request: &AlterHealingRequest) -> Result<(), ClientError> {
        self.change("/alter_healing", request).await
    }
}
